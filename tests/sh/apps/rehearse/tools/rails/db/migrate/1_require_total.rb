class RequireTotal < ActiveRecord::Migration[6.1]
  def change
    change_column_null :orders, :total, false
  end
end
